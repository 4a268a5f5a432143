import { PlusIcon } from 'lucide-react';
import { change, type Schemas } from '../../api/client';
import { useApi } from '../../api/hooks';
import { Action, ActionForm } from '../../components/Action';
import { Checkbox, type Fields, Input, Select } from '../../components/Form';
import { PAGED, PagedList } from '../../components/PagedList';
import { Badge, StateBadge } from '../../components/Status';
import { t } from '../../i18n/translate';
import { usePaging } from '../../lib/location';
import { PERMISSIONS, ResourceFields, submittedResource } from './ResourceFields';

export function Rules() {
  const query = useApi('/rules', usePaging(), PAGED);
  return (
    <PagedList
      label="Rules"
      query={query}
      empty="No rules yet"
      toolbar={<AddRule />}
      rowKey={(r) => JSON.stringify(r)}
      columns={[
        ['User', (r) => r.user, 'wide'],
        ['Decision', (r) => <StateBadge state={r.decision === 'Allow' ? ['Allow', 'good'] : ['Deny', 'bad']} />],
        ['Permissions', (r) => r.actions.join(', ')],
        [
          'Resource',
          (r) => (
            <>
              <code>{r.resource}</code> {r.policy === 'Default' && <Badge>{t('Default')}</Badge>}
            </>
          ),
          'wide',
        ],
        ['Source address', (r) => r.sourceIps?.join(', ') || t('Any'), 'wide'],
        ['Stored on', (r) => r.brokers.join(', '), 'wide'],
        ['Actions', (r) => <DeleteRule rule={r} />, 'actions'],
      ]}
    />
  );
}

function AddRule() {
  const split = (text: string) => text.split(/[\s,;]+/).filter(Boolean);
  const save = async (field: Fields) => {
    const { warnings } = await change(
      'put',
      '/users/{user}/rules',
      { user: field('user').trim() },
      {
        resource: submittedResource(field),
        actions: split(field('actions')),
        sourceIps: split(field('sources')),
        decision: field('decision') === 'Allow' ? 'Allow' : 'Deny',
      },
    );
    return warnings.join(' ') || {};
  };
  return (
    <Action label="Add rule" icon={PlusIcon} look="primary">
      <ActionForm confirm="Save" run={save}>
        <div className="fields">
          <Input label="User" name="user" required />
          <Select label="Decision" name="decision">
            <option value="Allow">{t('Allow')}</option>
            <option value="Deny">{t('Deny')}</option>
          </Select>
        </div>
        <div className="fields">
          <ResourceFields placeholder="orders-*" />
        </div>
        <fieldset>
          <legend>{t('Permissions')}</legend>
          {PERMISSIONS.map((name) => (
            <Checkbox key={name} name="actions" value={name}>
              {name}
            </Checkbox>
          ))}
        </fieldset>
        <Input
          label="Source address"
          name="sources"
          placeholder={t('Any')}
          hint="IP addresses or CIDR ranges, separated by commas."
        />
        <p className="muted">{t('This replaces the user’s rule for the same resource, if there is one.')}</p>
      </ActionForm>
    </Action>
  );
}

function DeleteRule({ rule: { user, resource, policy } }: { rule: Schemas['Rule'] }) {
  return (
    <Action label="Delete" subject={resource} look="danger">
      <ActionForm
        confirm="Delete"
        destructive
        run={() => change('delete', '/users/{user}/rules', { user, resource, policy })}
      >
        <p>{t('The remaining rules of {0} then decide about this resource.', user)}</p>
      </ActionForm>
    </Action>
  );
}
